// Sample services for measuring the fault search. Each has a correct form, and most have bugs that can be switched on.

import { accounts } from './accounts.js';
import { boxOffice } from './box-office.js';
import { dnsController } from './dns-controller.js';
import { imageStudio } from './image-studio.js';
import { printShop } from './print-shop.js';
import { wiki } from './wiki.js';
import type { Service } from './world.js';

export const services: readonly Service[] = [boxOffice, wiki, dnsController, accounts, imageStudio, printShop];
