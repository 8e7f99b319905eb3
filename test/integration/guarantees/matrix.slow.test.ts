import { pairwiseCells } from './cells.js';
import { describeCells } from './matrix.js';

describeCells(pairwiseCells());
